# A backup replaces the data of a volume that is in use on the leader's node.
cluster managers=1 workers=1
service-create name=db image=db:1 mount=src=data,dst=/data on=h1
volume-backup volume=data
+4s crash-point
volume-restore volume=data force=true
complete-command
