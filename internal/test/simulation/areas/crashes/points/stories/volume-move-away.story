# A volume leaves the leader's node, so the crash also interrupts the sender of the data.
cluster managers=1 workers=1
service-create name=db image=db:1 mount=src=data,dst=/data on=h1
service-update name=db constraint-rm=node.hostname==h1
+1s crash-point
volume-move volume=data to=h2
complete-command
