"""Find why an application cannot use a healthy cluster: compare its settings with the members' demands. Only reads."""
