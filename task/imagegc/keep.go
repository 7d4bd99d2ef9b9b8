package imagegc

import "github.com/shoal-cluster/shoal/cluster/api"

// Keep protects the image with the given name from removal until release is called. It is for images that neither a
// container nor a revision refers to, such as the base image of a running build. Keep waits for a removal in progress.
func (c *Collector) Keep(name string) (release func()) {
	name = fullName(name)
	c.removing.Lock()
	defer c.removing.Unlock()
	c.keeps[name]++
	return func() {
		c.removing.Lock()
		defer c.removing.Unlock()
		c.keeps[name]--
		if c.keeps[name] == 0 {
			delete(c.keeps, name)
		}
	}
}

// isKept reports whether Keep protects an image. The caller holds c.removing.
func (c *Collector) isKept(i api.LocalImage) bool {
	for name := range c.keeps {
		if hasName(i, name) {
			return true
		}
	}
	return false
}
