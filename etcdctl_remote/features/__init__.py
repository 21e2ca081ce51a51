"""What users ask for. Each folder holds all that only its feature uses: procedures, steps, scripts and views.

A feature imports the core, and the features below it in the rule `features` of `pyproject.toml`.
"""
