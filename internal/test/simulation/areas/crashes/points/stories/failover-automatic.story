# The leader promotes the volume replica on its own node. The former home node returns later.
cluster managers=1 workers=1
service-create name=db image=db:1 mount=src=data,dst=/data,volume-label=shoal.copies=3,volume-label=shoal.copies.every=15s,volume-label=shoal.copies.failover=5s on=h2
service-update name=db constraint-rm=node.hostname==h2 constraint=node.hostname!=h3
+10s crash-point
home-lost volume=data for=45s
