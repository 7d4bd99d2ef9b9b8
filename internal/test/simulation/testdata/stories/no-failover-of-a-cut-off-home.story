# A home node that is only cut off keeps writing. Without a label that accepts the loss, its volume waits for it.
seed 1
cluster managers=3 workers=0
db-create name=db1 volume=data1 copies=2
+30s home-lost volume=data1 for=11m cut=true
