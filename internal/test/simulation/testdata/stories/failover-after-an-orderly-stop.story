# Without a label that accepts a loss, a volume fails over automatically only after an orderly stop of its home node.
seed 1
cluster managers=3 workers=0
db-create name=db1 volume=data1 copies=2 mounts=second
+30s home-stop volume=data1 how=host for=11m expect=failover
