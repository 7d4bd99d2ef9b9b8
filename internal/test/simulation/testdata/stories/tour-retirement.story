# Servers are retired with "node rm --drain": the leader on its own daemon, and then the nodes that have the data.
# No record is lost, and the restore point still works when its node has gone.
seed 1
cluster managers=5 workers=1
db-create name=db1 volume=data1 copies=2 copies.every=10s copies.limit=100kB/s large=true
replica-wait volume=data1
ledger-deploy version=1 must-succeed=true
+3s ledger-deploy version=2 points=always must-succeed=true
+15s node-retire host=leader on-itself=true must-succeed=true
+5s node-retire host=runs:ledger_db interrupt=1s must-succeed=true
+5s node-retire host=runs:db1 must-succeed=true
+3s ledger-rollback must-succeed=true
