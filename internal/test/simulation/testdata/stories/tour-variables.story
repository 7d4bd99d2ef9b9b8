# Variables change without the project's files, survive a checkout without .env, and return in a rollback.
seed 1
cluster managers=1 workers=1
env-up must-succeed=true
env-set value=red must-succeed=true
env-up clean=true must-succeed=true
env-set value=green must-succeed=true
env-rollback must-succeed=true
