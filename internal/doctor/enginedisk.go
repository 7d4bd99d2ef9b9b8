package doctor

import (
	"fmt"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// EngineDisk describes the disk that holds the container engine's images, containers and volumes.
type EngineDisk struct {
	FileSystem api.FileSystem
	ImageGC    int    // the disk usage in percent above which unused images are removed; 0 if images are never removed
	Stuck      string // why no image can be removed although disk usage is above ImageGC; "" otherwise
}

// nearlyFull is the disk usage in percent above which doctor warns, if image garbage collection is disabled.
const nearlyFull = 90

// needsImageGC reports whether the disk is nearly full while image garbage collection is off.
func (d *EngineDisk) needsImageGC() bool { return d.ImageGC == 0 && d.FileSystem.Full() > nearlyFull }

// staysFull reports whether image garbage collection cannot free enough space.
func (d *EngineDisk) staysFull() bool {
	return d.ImageGC > 0 && d.FileSystem.Full() > float64(d.ImageGC) && d.Stuck != ""
}

func (f *findings) engineDisk(d *EngineDisk, uses string) {
	if d == nil {
		return
	}
	fs := d.FileSystem
	text := fmt.Sprintf("the disk with the engine's images and containers is %.0f %% full: %s free", fs.Full(), units.BytesSize(float64(fs.Free)))
	const look = `"shoal df" shows what is using the disk space`
	switch {
	case fs.InodesFull() > nearlyFull:
		f.warn(CheckDisk, fs.Dir, fmt.Sprintf("%s, but only %d of %d inodes free", text, fs.FreeInodes, fs.Inodes),
			`remove small files; "du --inodes -x -d 3 `+fs.Dir+` | sort -n" shows where they are`)
	case d.needsImageGC():
		f.warn(CheckDisk, fs.Dir, text+uses, `"shoal swarm update --image-gc 80%" lets nodes remove unused images automatically; `+look)
	case d.staysFull():
		f.warn(
			CheckDisk,
			fs.Dir,
			fmt.Sprintf("%s. Unused images should be removed above %d %% disk usage, but no image can be removed: %s", text+uses, d.ImageGC, oneLine(d.Stuck)),
			"remove data that you no longer need, or use a larger disk; "+look,
		)
	default:
		f.ok(CheckDisk, fs.Dir, text)
	}
}
