# The operator promotes the volume replica on the leader's node. The former home node returns later.
cluster managers=1 workers=1
service-create name=db image=db:1 mount=src=data,dst=/data,volume-label=shoal.copies=3,volume-label=shoal.copies.every=15s on=h2
service-update name=db constraint-rm=node.hostname==h2 constraint=node.hostname!=h3
+10s home-lost volume=data for=30s &
+18s crash-point
volume-failover volume=data
complete-command
