# A task started while the leader's clock was two hours ahead. After the clock was corrected, the update waited for those two hours.
seed 3025
cluster managers=1 workers=1
+0s owner-deploy stack=red
+0s token-create token=ci
+0s token-routine token=ci stack=red do=scale
+0s token-routine token=ci stack=red do=force
+0s clock-jump host=leader for=36.7s by=1h56m43.8s after=72ms
