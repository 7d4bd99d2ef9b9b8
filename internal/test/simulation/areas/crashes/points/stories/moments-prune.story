# A continuous backup removes expired moments and states, and the data of a stack that was removed.
cluster managers=1 workers=1
journal-deploy name=shop on=h2
journal-deploy name=blog on=h1
moments-start span=1m
+5s journal-remove name=blog
+70s crash-point
+5s wait
