package testbed

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
)

// engineFiles are the directories below an engine's /var/lib/docker in which it
// keeps images, if it uses overlay2.
var engineFiles = []string{"image/overlay2", "overlay2"}

// webFiles is a tar archive of the engine's image directories with the test images. It is taken from the
// first engine in this process that imported the images. Unpacking the archive before an engine starts takes
// one fiftieth of the CPU time of importing the images.
var webFiles atomic.Pointer[[]byte]

func (h *Host) engineDir() string { return filepath.Join(h.Dir(), "var/lib/docker") }

// saveImages returns an archive of the images of the host's engine, or nil if
// it does not use overlay2.
func (h *Host) saveImages() ([]byte, error) {
	for _, dir := range engineFiles {
		if _, err := os.Stat(filepath.Join(h.engineDir(), dir)); err != nil {
			return nil, nil // The engine uses a storage driver other than overlay2.
		}
	}
	var stderr bytes.Buffer
	cmd := exec.Command("tar", append([]string{"-C", h.engineDir(), "-cf", "-"}, engineFiles...)...)
	cmd.Stderr = &stderr
	archive, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("save the images of %s: %w: %s", h.Name, err, &stderr)
	}
	return archive, nil
}

// loadImages unpacks what saveImages returned. The engine must not be running.
func (h *Host) loadImages(archive []byte) error {
	cmd := exec.Command("tar", "-C", h.engineDir(), "-xpf", "-")
	cmd.Stdin = bytes.NewReader(archive)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("load images for %s: %w: %s", h.Name, err, out)
	}
	return nil
}
