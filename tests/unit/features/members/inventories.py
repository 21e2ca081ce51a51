"""Inventory files for the tasks that edit them."""

HEAD = 'cluster: demo\nversion: "3.6.14"\nnodes:\n'
THREE_NODES = HEAD + "  n1: 10.0.0.1\n  n2: 10.0.0.2\n  n3: 10.0.0.3 # third\n"
