# A volume moves to the leader's node, so the crash also interrupts the receiver of the data.
cluster managers=1 workers=1
service-create name=db image=db:1 mount=src=data,dst=/data on=h2
service-update name=db constraint-rm=node.hostname==h2
+1s crash-point
volume-move volume=data to=h1
complete-command
