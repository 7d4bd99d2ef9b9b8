package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestVolumeGetsTheLayoutOfItsDirectory(t *testing.T) {
	type files = map[string]string
	file := mounting("./x:/x")
	for name, c := range map[string]struct {
		files      files
		mode       fs.FileMode
		file, want string
		remote     bool
	}{
		"plain":      {files: files{"x/.gitkeep": ""}, mode: 0o755, file: file},
		"open":       {files: files{"x/.gitkeep": ""}, mode: 0o777, file: file, want: ". 777, nocopy"},
		"tree":       {files: files{"x/a/.gitkeep": ""}, mode: 0o755, file: file, want: ". 755, a 700"},
		"from git":   {files: files{"x/a/.gitkeep": ""}, mode: 0o755, file: file, want: ". 777, a 777", remote: true},
		"with files": {files: files{"x/a/b": ""}, mode: 0o770, file: file + "x-shoal-paths: {./x: volume}", want: ". 770, nocopy"},
		"read-only":  {files: files{"x/a/.gitkeep": ""}, mode: 0o755, file: mounting("./x:/x:ro")},
	} {
		dir := folder(t, c.files)
		if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(filepath.Join(dir, "x"), c.mode)); err != nil {
			t.Fatal(err)
		}
		first := mustAttach(t, Input{Dir: dir, Remote: c.remote}, c.file, Deployed{})
		var got []string
		for _, local := range first.Copies {
			for _, h := range local.Layout {
				below, _ := filepath.Rel(local.Layout[0].Name, h.Name)
				got = append(got, fmt.Sprintf("%s %o", below, h.Mode))
			}
		}
		if first.Services[0].Spec.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.NoCopy {
			got = append(got, "nocopy")
		}
		if text := strings.Join(got, ", "); text != c.want {
			t.Errorf("%s: got %q, want %q", name, text, c.want)
		}
		for _, checkout := range []string{dir, t.TempDir()} {
			next := mustAttach(t, Input{Dir: checkout}, c.file, first.deployed())
			if diffs := Differences(first.Services[0].Spec, next.Services[0].Spec); len(diffs)+len(next.Copies) > 0 {
				t.Errorf("%s: the next deployment changes %v, and copies %v", name, diffs, next.Copies)
			}
		}
	}
}
