# The output and the exit codes of commands.
seed 1
cluster managers=1 workers=2
try-history
try-explain
try-exit-codes
try-privileged-stack
