# The labels and commands of volumes.
# A restore moves only a complete volume replica to the trash. At 100kB/s, the second restore may find an incomplete one.
seed 1
cluster managers=1 workers=1
db-create name=db1 volume=data1 copies=2 copies.every=10s copies.failover=manual copies.limit=100kB/s large=true
replica-wait volume=data1
db-stay name=db1
volume-look volume=data1
volume-label volume=data1 add=may-shrink=true
volume-label volume=data1 add=pause=false
volume-label volume=data1 add=trash=1h
volume-backup volume=data1
volume-backup volume=data1
backup-rm volume=data1
volume-restore volume=data1 force=true
+2s trash-rm volume=data1
volume-restore volume=data1 force=true
+2s volume-undelete volume=data1 to=data1-old
volume-move volume=data1 cancel=0s limit=100kB/s
+5s volume-move volume=data1
+12s volume-failover volume=data1 force=true
volume-confirm volume=data1
db-replace old=db1 name=db2 volume=data1 rm=data
db-create name=db3 volume=data3 label=home=true with=sleep
db-create name=db4 volume=data4 label=backup.before=echo
db-create name=db5 volume=data5 label=backup.after=echo
db-create name=db6 volume=data6 label=overlap=true
