# An anti-affinity group without a spare node is updated in both orders, and waits for a drained node.
seed 1
cluster managers=1 workers=1
apart-deploy version=1 order=stop-first must-succeed=true
+6s apart-deploy version=2 order=stop-first must-succeed=true
apart-deploy version=3 order=start-first must-succeed=true
node-drain host=h2 for=5s
