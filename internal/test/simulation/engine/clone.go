package engine

import "maps"

// CopyFrom gives a new engine the images and the volumes of another engine. The caller copies the files.
func (e *Engine) CopyFrom(original *Engine) {
	original.images.mu.Lock()
	images, names := maps.Clone(original.images.images), maps.Clone(original.images.names)
	original.images.mu.Unlock()
	e.images.mu.Lock()
	e.images.images, e.images.names = images, names
	e.images.mu.Unlock()

	original.mu.Lock()
	defer original.unlock()
	e.mu.Lock()
	defer e.unlock()
	for name, v := range original.volumes {
		copied := *v
		copied.Mountpoint = e.VolumePath(name)
		e.volumes[name] = &copied
	}
}
