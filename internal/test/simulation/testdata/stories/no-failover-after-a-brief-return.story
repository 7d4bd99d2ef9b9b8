# The replica is final, but the home node has written again before it is cut off. An automatic failover would lose records.
seed 1
cluster managers=1 workers=2
node-drain host=h1
+5s db-create name=db1 volume=data1 copies=2
+30s home-stop volume=data1 how=host for=20s then-cut=11m
