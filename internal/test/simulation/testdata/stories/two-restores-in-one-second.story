# Two restores of a volume in the same second set its data aside under the same name. The second one never ended, and the service stayed down.
seed 1
cluster managers=1 workers=0
+0s db-create name=db1 volume=data1
+4s volume-backup volume=data1
+0s volume-restore volume=data1 force=true
+0s volume-restore volume=data1 force=true
+0s volume-restore volume=data1 force=true
+0s volume-restore volume=data1 force=true
