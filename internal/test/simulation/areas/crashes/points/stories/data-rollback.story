# A Compose project with two groups of volumes is rolled back with its data.
cluster managers=1 workers=1
ledger-deploy version=1 pinned=true must-succeed=true
+3s ledger-deploy version=2 pinned=true must-succeed=true
+3s crash-point
ledger-rollback
complete-command
