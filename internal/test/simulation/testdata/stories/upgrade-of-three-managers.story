# An upgrade restarts the daemons of all managers. That must restart no task.
seed 1
cluster managers=3 workers=0
service-create name=web1 image=web:1
cluster-upgrade pause=2s
