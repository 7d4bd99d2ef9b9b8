# Upgrades and reboots continue through changes of the leader, and can be canceled.
seed 1
cluster managers=3 workers=1
service-create name=web1 image=web:1
swarm-upgrade version=99.0.0 expect=completed
node-reboot host=runs:web1 expect=completed
node-reboot host=runs:web1 cancel=2.5s expect=canceled
maintenance-window host=leader expect=completed
