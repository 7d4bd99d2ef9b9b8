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

	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

// checkOut writes the files of a commit into a new world-readable directory, and returns the commit's subject
// line. It writes nothing if the commit exceeds a size limit. Submodules and Git LFS files become dangling symlinks.
func checkOut(objects *store, commit plumbing.Hash, dir string) (string, error) {
	tree, subject, err := readCommit(objects, commit)
	if err != nil {
		return "", err
	}
	if err := checkLimits(objects, tree); err != nil {
		return subject, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	root, err := os.OpenRoot(dir) // os.Root ensures that no symlink in the commit can cause a write outside the directory.
	if err != nil {
		return "", err
	}
	defer root.Close()
	return subject, (&checkout{objects: objects, root: root}).tree(tree, ".", attributes{})
}

type checkout struct {
	objects *store
	root    *os.Root
}

func (c *checkout) tree(hash plumbing.Hash, dir string, rules attributes) error {
	entries, err := readTree(c.objects, hash)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name == ".gitattributes" && e.Mode.IsFile() && e.Mode != filemode.Symlink {
			text, err := readSmallBlob(c.objects, e.Hash, maxConfigFile)
			if err != nil {
				return err
			}
			rules = rules.with(dir, string(text))
		}
	}
	for _, e := range entries {
		switch name := path.Join(dir, e.Name); e.Mode {
		case filemode.Dir:
			if err = c.root.Mkdir(name, 0o755); err == nil {
				err = c.tree(e.Hash, name, rules)
			}
		case filemode.Submodule:
			err = c.root.Symlink(placeholder.Target(placeholder.Submodule), name)
		default:
			if err = c.blob(e, name, rules); err != nil {
				err = fmt.Errorf("file %q: %w", name, err)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *checkout) blob(e entry, name string, rules attributes) error {
	data, _, err := c.objects.open(plumbing.BlobObject, e.Hash)
	if err != nil {
		return err
	}
	// Symlinks and pointers are shorter than this, so they are read to the end, where their hash is verified.
	head, err := io.ReadAll(io.LimitReader(data, maxPath))
	switch {
	case err != nil:
		return err
	case e.Mode == filemode.Symlink:
		return c.root.Symlink(string(head), name)
	case isPointer(head):
		return c.root.Symlink(placeholder.Target(placeholder.LFSFile), name)
	}
	crlf, err := c.needsCRLF(e, name, rules)
	if err != nil {
		return err
	}
	file, err := c.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, permissions(e.Mode))
	if err != nil {
		return err
	}
	content := io.MultiReader(bytes.NewReader(head), data)
	if crlf {
		err = copyWithCRLF(file, content)
	} else {
		_, err = io.Copy(file, content)
	}
	return errors.Join(err, file.Close())
}

// needsCRLF reports whether git would write a file with CRLF line endings.
func (c *checkout) needsCRLF(e entry, name string, rules attributes) (bool, error) {
	wants, ifText := rules.wantsCRLF(name)
	if !wants || !ifText {
		return wants, nil
	}
	data, _, err := c.objects.open(plumbing.BlobObject, e.Hash)
	if err != nil {
		return false, err
	}
	return isLFText(data)
}

func permissions(mode filemode.FileMode) os.FileMode {
	if mode == filemode.Executable {
		return 0o755
	}
	return 0o644
}
