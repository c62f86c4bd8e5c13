"""The mathematics of privacy for each person.

- `accountant`: converts between noise, cost and epsilon.
- `grid`: clips changes to integers, and draws integer noise from a seed.
"""
