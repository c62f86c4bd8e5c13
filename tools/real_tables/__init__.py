"""`make real-tables`: public tables go through Hanse's commands, and other libraries judge the results."""
