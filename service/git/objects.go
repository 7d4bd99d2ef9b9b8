package git

import (
	"bytes"
	"io"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
)

// This file parses git commits and trees itself, because go-git's package for them depends on OpenPGP, which
// would add half a megabyte to the binary for all users.

// maxObject is the maximum size of a git commit or tree object.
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

// readSmallBlob returns the content of a file, or nil if the file has more than limit bytes.
func readSmallBlob(objects *store, hash plumbing.Hash, limit int64) ([]byte, error) {
	r, size, err := objects.open(plumbing.BlobObject, hash)
	if err != nil || size > limit {
		return nil, err
	}
	return io.ReadAll(r)
}

// readCommit returns a commit's tree, and the first line of its message.
func readCommit(objects *store, commit plumbing.Hash) (tree plumbing.Hash, subject string, err error) {
	data, err := readObject(objects, plumbing.CommitObject, commit)
	if err != nil {
		return tree, "", err
	}
	return parseCommit(data)
}

// readAuthor returns the name of a commit's author without the email address, or "" if the commit has none.
func readAuthor(objects *store, commit plumbing.Hash) string {
	data, _ := readObject(objects, plumbing.CommitObject, commit) // The checkout has already read this object.
	return parseAuthor(data)
}

func parseAuthor(commit []byte) string {
	headers, _, _ := strings.Cut(string(commit), "\n\n")
	_, author, _ := strings.Cut(headers, "\nauthor ")
	author, _, _ = strings.Cut(author, "\n")
	name, _, _ := strings.Cut(author, "<")
	return strings.TrimSpace(strings.ToValidUTF8(name[:min(len(name), maxSubject)], ""))
}

// readTree returns the entries of a git tree.
func readTree(objects *store, tree plumbing.Hash) (entries []entry, err error) {
	data, err := readObject(objects, plumbing.TreeObject, tree)
	for err == nil && len(data) > 0 {
		var e entry
		e, data, err = cutEntry(data)
		entries = append(entries, e)
	}
	return entries, err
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

// entry is a file or folder in a git tree.
type entry struct {
	Name string
	Mode filemode.FileMode
	Hash plumbing.Hash
}

// cutEntry parses "MODE NAME\x00HASH" from the beginning of a git tree object. The name must be a single path
// component.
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
