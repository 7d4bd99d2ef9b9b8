# A highly available group of volumes stays through a short outage, leaves a node that reboots or is drained, and fails over.
seed 1
cluster managers=3 workers=0
db-create name=db1 volume=data1 ha=true mounts=second
+5s replica-wait volume=data1
home-lost volume=data1 for=5s cut=true
+10s node-reboot host=runs:db1 expect=completed
node-drain host=runs:db1 for=10s
+5s home-lost volume=data1 for=30s cut=true
