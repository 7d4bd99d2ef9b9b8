package git

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
)

// lfsPointer begins the text that Git LFS stores in place of a file.
const lfsPointer = "version https://git-lfs.github.com/spec/v1\n"

// checkOut writes the files of a commit into a new directory, for everybody to read, and returns its subject. It
// writes nothing if the commit exceeds a limit.
func checkOut(objects *store, commit plumbing.Hash, dir string) (string, error) {
	data, err := readObject(objects, plumbing.CommitObject, commit)
	if err != nil {
		return "", err
	}
	tree, subject, err := parseCommit(data)
	if err != nil {
		return "", err
	}
	if err := checkLimits(objects, tree); err != nil {
		return subject, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	root, err := os.OpenRoot(dir) // no link in the commit leads out of it
	if err != nil {
		return "", err
	}
	defer root.Close()
	return subject, (&checkout{objects: objects, root: root}).tree(tree, ".")
}

type checkout struct {
	objects *store
	root    *os.Root
}

func (c *checkout) tree(hash plumbing.Hash, dir string) error {
	data, err := readObject(c.objects, plumbing.TreeObject, hash)
	if err != nil {
		return err
	}
	for len(data) > 0 {
		var e entry
		if e, data, err = cutEntry(data); err != nil {
			return err
		}
		switch name := path.Join(dir, e.Name); e.Mode {
		case filemode.Dir:
			if err = c.root.Mkdir(name, 0o755); err == nil {
				err = c.tree(e.Hash, name)
			}
		case filemode.Submodule:
			err = c.missing(name, "submodule")
		default:
			if err = c.blob(e, name); err != nil {
				err = fmt.Errorf("file %q: %w", name, err)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// missing stands in for what is not fetched, with a link that leads nowhere. An empty folder or the pointer to a file
// would be deployed as if it were the real thing.
func (c *checkout) missing(name, kind string) error {
	return c.root.Symlink("/"+kind+"-is-not-fetched", name)
}

func (c *checkout) blob(e entry, name string) error {
	data, _, err := c.objects.open(plumbing.BlobObject, e.Hash)
	if err != nil {
		return err
	}
	head, err := io.ReadAll(io.LimitReader(data, maxPath))
	switch {
	case err != nil:
		return err
	case e.Mode == filemode.Symlink:
		return c.root.Symlink(string(head), name)
	case bytes.HasPrefix(head, []byte(lfsPointer)):
		if _, err := io.Copy(io.Discard, data); err != nil { // the hash is verified at the end
			return err
		}
		return c.missing(name, "lfs-file")
	}
	mode := os.FileMode(0o644)
	if e.Mode == filemode.Executable {
		mode = 0o755
	}
	file, err := c.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, io.MultiReader(bytes.NewReader(head), data))
	return errors.Join(err, file.Close())
}
