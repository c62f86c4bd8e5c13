"""The mathematics of privacy for each person.

- `accountant`: converts between noise, cost and epsilon.
- `budget`: what trainings have spent and may spend.
- `integer_grid`: clips changes to integers, and draws integer noise from a seed.
"""
