package git

import (
	"bytes"
	"io"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
)

// Commits and trees are read here: go-git's package for them brings OpenPGP, half a megabyte in everybody's binary.

// maxObject bounds a commit or a tree.
const maxObject = 64 << 20

const errMalformed = commitError("the repository has a malformed commit or tree")

func readObject(objects *store, kind plumbing.ObjectType, hash plumbing.Hash) ([]byte, error) {
	r, size, err := objects.open(kind, hash)
	if err != nil {
		return nil, err
	}
	if size > maxObject {
		return nil, errTooLarge
	}
	return io.ReadAll(r)
}

// parseCommit returns a commit's tree, and the first line of its message.
func parseCommit(data []byte) (tree plumbing.Hash, subject string, err error) {
	headers, message, _ := strings.Cut(string(data), "\n\n")
	first, _, _ := strings.Cut(headers, "\n")
	hash, ok := strings.CutPrefix(first, "tree ")
	if !ok || !plumbing.IsHash(hash) {
		return tree, "", errMalformed
	}
	subject, _, _ = strings.Cut(message, "\n")
	return plumbing.NewHash(hash), strings.TrimSpace(strings.ToValidUTF8(subject[:min(len(subject), maxSubject)], "")), nil
}

// entry is a file or folder of a tree.
type entry struct {
	Name string
	Mode filemode.FileMode
	Hash plumbing.Hash
}

// cutEntry reads "MODE NAME\x00HASH" from the beginning of a tree. The name is that of one file within it.
func cutEntry(data []byte) (e entry, rest []byte, err error) {
	head, rest, _ := bytes.Cut(data, []byte{0})
	mode, name, _ := strings.Cut(string(head), " ")
	e.Mode, err = filemode.New(mode)
	if err != nil || len(rest) < len(e.Hash) || name == "" || name == "." || name == ".." || strings.Contains(name, "/") {
		return e, nil, errMalformed
	}
	e.Name = name
	return e, rest[copy(e.Hash[:], rest):], nil
}
