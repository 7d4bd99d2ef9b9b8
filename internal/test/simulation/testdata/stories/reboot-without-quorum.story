# A worker that reboots without the managers serves its tasks and reaches those of another worker. It starts a task with
# a secret only with --offline-secrets, and never an exclusive task or a database that has a volume replica.
seed 1
cluster managers=1 workers=2
service-create name=web1 image=web:1 port=8001 on=h2
service-create name=web2 image=web:1 port=8002 on=h3
service-create name=web3 image=web:1 secret=key1 on=h2
service-create name=web4 image=web:1 shoal.exclusive=true on=h2
+3s reboot-without-quorum host=h2
+10s cluster-update offline-secrets=true api-port=2376
+15s reboot-without-quorum host=h2
+10s node-drain host=h1
db-create name=db1 volume=data1 copies=2 copies.every=10s
+20s reboot-without-quorum host=runs:db1
