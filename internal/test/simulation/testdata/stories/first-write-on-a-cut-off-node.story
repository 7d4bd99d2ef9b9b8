# A container first writes to its project files while its node is cut off. The leader cannot know that, and replaces the
# task on another node. The cluster must still converge.
seed 8400144
cluster managers=3 workers=0
+0s project-mount kind=anonymous down=true agree=true remove-orphans=true
+0s project-mount kind=files down=false agree=true remove-orphans=true &
+420ms isolate host=h3 for=31s
