package doctor

import (
	"fmt"

	"github.com/docker/go-units"

	"shoal/cluster/api"
)

// EngineDisk describes the disk that holds the container engine's images, containers and volumes.
type EngineDisk struct {
	FileSystem api.FileSystem
	ImageGC    int    // the disk usage in percent above which unused images are removed; 0 if images are never removed
	Stuck      string // why no image can be removed although disk usage is above ImageGC; "" otherwise
}

// nearlyFull is the disk usage in percent above which doctor warns, if image garbage collection is disabled.
const nearlyFull = 90

func (f *findings) engineDisk(d *EngineDisk) {
	if d == nil {
		return
	}
	fs := d.FileSystem
	text := fmt.Sprintf("the disk with the engine's images and containers is %.0f %% full: %s free", fs.Full(), units.BytesSize(float64(fs.Free)))
	const look = `"shoal df" shows what is using the disk space`
	switch {
	case d.ImageGC == 0 && fs.Full() > nearlyFull:
		f.warn(CheckDisk, fs.Dir, text, `"shoal swarm update --image-gc 80%" lets nodes remove unused images automatically; `+look)
	case d.ImageGC > 0 && fs.Full() > float64(d.ImageGC) && d.Stuck != "":
		f.warn(
			CheckDisk,
			fs.Dir,
			fmt.Sprintf("%s. Unused images should be removed above %d %% disk usage, but no image can be removed: %s", text, d.ImageGC, oneLine(d.Stuck)),
			look+`; run "docker builder prune" and "docker volume prune" on this node to remove data that no container uses, or use a larger disk`,
		)
	default:
		f.ok(CheckDisk, fs.Dir, text)
	}
}
