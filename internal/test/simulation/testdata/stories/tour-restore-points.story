# A Compose project is rolled back with its data, the rollback is undone, and a preview gets a copy of the data.
seed 1
cluster managers=1 workers=1
ledger-deploy version=1 must-succeed=true
+3s ledger-deploy version=2 points=always must-succeed=true
+3s ledger-rollback must-succeed=true
+2s ledger-rollback to=2 must-succeed=true
+2s ledger-preview version=3 must-succeed=true
