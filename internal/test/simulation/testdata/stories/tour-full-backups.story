# Everything is backed up. A stack is copied and returned to the backup, and a new server then replaces the only one.
seed 1
cluster managers=1 workers=0
vault-deploy files=h1
+2s full-backup every=1d must-succeed=true
full-restore-plan
full-backup-verify must-succeed=true
+2s vault-restore copy=true must-succeed=true
vault-restore must-succeed=true
vault-restore deploy=true
+2s full-backup must-succeed=true
full-backup-stop must-succeed=true
cluster-restore managers=off all=true
full-restore-repeat
