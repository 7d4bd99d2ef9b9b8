# All managers are lost with their data. A new server restores everything, and a worker keeps its own data.
cluster managers=1 workers=1
vault-deploy files=h2
+2s full-backup must-succeed=true every=1d
crash-point
cluster-restore managers=off all=true
full-restore-repeat
