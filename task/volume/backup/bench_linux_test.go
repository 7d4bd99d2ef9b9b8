package backup

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

// BenchmarkVolume measures each operation on random data, with a directory as the target.
// Run it with -benchtime=1x.
func BenchmarkVolume(b *testing.B) {
	for _, c := range []struct{ files, size int64 }{{1, 512 << 20}, {100_000, 1 << 10}} {
		b.Run(fmt.Sprint(c.files, "x", c.size>>10, "KiB"), func(b *testing.B) {
			dir, random := b.TempDir(), rand.NewChaCha8([32]byte{})
			for i := range c.files {
				name := filepath.Join(dir, fmt.Sprint(i/1000, "/", i))
				must(b, os.MkdirAll(filepath.Dir(name), 0o755))
				f, err := os.Create(name)
				must(b, err)
				_, err = io.CopyN(f, random, c.size)
				must(b, err, f.Close())
			}
			measure := func(name string, run func(*testing.B)) {
				b.Run(name, func(b *testing.B) {
					b.SetBytes(c.files * c.size)
					debug.FreeOSMemory()
					must(b, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak memory counter
					for b.Loop() {
						run(b)
					}
					b.ReportMetric(peakMemory(b), "peak-MiB")
				})
			}
			var r *Repository
			parent := b // the repository must outlive the first measurement
			measure("first", func(b *testing.B) { r = openDirectory(parent, parent.TempDir()); backUp(b, r, dir) })
			measure("unchanged", func(b *testing.B) { backUp(b, r, dir) })
			measure("verify", func(b *testing.B) {
				_, _, err := r.Verify(b.Context(), Latest, ReadOptions{})
				must(b, err)
			})
			measure("restore", func(b *testing.B) {
				_, _, err := r.Restore(b.Context(), Latest, parent.TempDir(), ReadOptions{})
				must(b, err)
			})
		})
	}
}

func peakMemory(b *testing.B) (mib float64) {
	status, err := os.ReadFile("/proc/self/status")
	must(b, err)
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(after, &mib)
	must(b, err)
	return mib / 1024
}
