package git

import (
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
)

// These are the size limits of a commit. They are needed because a few bytes of git trees that refer to each
// other can expand to any number of files.
const (
	maxBytes = 2 << 30
	maxFiles = 200_000 // Directories count as files too.
	maxPath  = 4096
	maxName  = 255
	// maxTreeBytes limits the total size of a commit's tree objects. It is large enough for maxFiles entries
	// with names of maxName bytes.
	maxTreeBytes = 64 << 20
)

// commitError is a defect of the commit itself, so downloading that commit again cannot succeed.
type commitError string

func (e commitError) Error() string { return string(e) }

var errTooLarge = commitError(fmt.Sprintf("the commit is too large: the limits are %d GiB and %d files and folders", maxBytes>>30, maxFiles))

// checkLimits returns an error if the files of a git tree exceed a limit. It writes nothing, and reads the
// content of only tree objects.
func checkLimits(objects *store, tree plumbing.Hash) error {
	return (&counter{objects: objects}).addTree(tree, 0)
}

// counter adds up the files and bytes that a checkout would read and write. A git tree is counted each time
// that it occurs. Counting stops at the first exceeded limit, so the limits also bound the time and memory
// that counting takes.
type counter struct {
	objects          *store
	files            int
	bytes, treeBytes int64
}

// addTree counts a folder whose path has pathLen bytes, including the final slash.
func (c *counter) addTree(hash plumbing.Hash, pathLen int) error {
	data, err := readObject(c.objects, plumbing.TreeObject, hash)
	if err != nil {
		return err
	}
	c.treeBytes += int64(len(data))
	if c.treeBytes > maxTreeBytes {
		return errTooLarge
	}
	for len(data) > 0 {
		var e entry
		if e, data, err = cutEntry(data); err != nil {
			return err
		}
		if err := c.addEntry(e, pathLen); err != nil {
			return err
		}
	}
	return nil
}

func (c *counter) addEntry(e entry, pathLen int) error {
	c.files++
	switch {
	case c.files > maxFiles:
		return errTooLarge
	case len(e.Name) > maxName:
		return commitError(fmt.Sprintf("a file name can have at most %d bytes, but %.40q... is longer", maxName, e.Name))
	case pathLen-1 > maxPath:
		return commitError(fmt.Sprintf("a folder path in the commit is longer than the limit of %d bytes", maxPath))
	case e.Mode == filemode.Dir:
		return c.addTree(e.Hash, pathLen+len(e.Name)+1)
	case e.Mode == filemode.Submodule:
		return nil
	}
	_, size, err := c.objects.open(plumbing.BlobObject, e.Hash)
	if err != nil {
		return err
	}
	c.bytes += size
	switch {
	case c.bytes > maxBytes:
		return errTooLarge
	case e.Mode == filemode.Symlink && size >= maxPath:
		return commitError(fmt.Sprintf("the target of symlink %q has %d bytes, and the limit is %d", e.Name, size, maxPath-1))
	}
	return nil
}
