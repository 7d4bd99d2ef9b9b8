# A manager was demoted while it was cut off, and refused the new leader, which had joined meanwhile. It stayed Down.
seed 1
cluster managers=3 workers=0
+0s raft-log-shorten entries=5
+15s isolate host=h1 for=40s &
+4s node-demote host=h1
+1s node-add role=manager
+5s node-demote host=h2
+1s node-demote host=h3
