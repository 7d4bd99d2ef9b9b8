# Secrets as variables, and lifecycle hooks.
seed 1
cluster managers=1 workers=1
try-secret-variable
try-hooks
try-failing-hook stage=pre-start
try-failing-hook stage=post-start
try-endless-hook stage=pre-start
try-endless-hook stage=post-start
