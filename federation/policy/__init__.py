"""The parts of an owner's rule that programs other than the agent use too. Pure.

A gate and an attested aggregator both check `members`, the keys of known members, and `aggregators`, the
aggregators that an owner accepts. `rule_losses` lists what a rule takes away from a training.
"""
