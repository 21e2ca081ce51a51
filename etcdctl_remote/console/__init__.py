"""Everything that is shown or asked: texts, tables, JSON documents, progress and questions."""
