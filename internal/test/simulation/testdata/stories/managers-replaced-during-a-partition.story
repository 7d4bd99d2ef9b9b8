# A worker is cut off while its only manager is replaced. It must find the new manager.
seed 1
cluster managers=1 workers=2
+2s partition hosts=h3 for=12s &
+5s node-leave host=h1 remove=first rejoin=8.7s
