# A home node whose engine or host stops in order sends its last writes, so the failover loses no record.
seed 1
cluster managers=3 workers=0
db-create name=db1 volume=data1 ha=true mounts=second stop=3s
+5s replica-wait volume=data1
+25s home-stop volume=data1 how=engine for=40s
+40s home-stop volume=data1 how=host for=40s
+5s db-create name=db2 volume=data2 copies=2 copies.every=1h stop=3s
+40s home-stop volume=data2 how=engine for=5s
+40s home-stop volume=data2 how=engine for=40s failover=true
+40s home-stop volume=data2 how=host for=20s failover=true
