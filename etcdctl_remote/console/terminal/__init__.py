"""How anything is shown or asked: output, tables, colours and questions."""
