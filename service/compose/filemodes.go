package compose

import (
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// Docker Compose mounts the file of a secret or config with its own mode. A Compose project keeps the parts of that mode that
// take no access away from a container.

// withFileMode completes a reference that sets no mode and no owner. key and s are the service that uses the file.
func (c converter) withFileMode(r fileRef, key string, s types.ServiceConfig, file string) fileRef {
	if c.semantics != ComposeSemantics || file == "" || c.disk.none {
		return r
	}
	info, err := os.Stat(file)
	if err != nil {
		// A checkout without the file keeps the secret's content, so it keeps the mode, too.
		return deployedReference(r, c.disk.inputs.deployedContainer(c.deployedName(c.stack, key)))
	}
	uid, gid, hasOwner := projectdir.OwnerOf(info)
	user, _, _ := strings.Cut(s.User, ":")
	// An entrypoint that starts as root may change to a user who could not read a private file.
	isOwnedByUser := hasOwner && uid != 0 && user == strconv.Itoa(uid)
	r.mode = modeInContainer(info.Mode(), isOwnedByUser)
	if r.mode&otherRead == 0 {
		r.uid, r.gid = strconv.Itoa(uid), strconv.Itoa(gid)
	}
	return r
}

const (
	otherRead    fs.FileMode = 0o004
	ownerRead    fs.FileMode = 0o400
	ownerExecute fs.FileMode = 0o100
)

func modeInContainer(local fs.FileMode, isOwnedByUser bool) fs.FileMode {
	switch {
	case !local.IsRegular():
		return 0o444
	case isOwnedByUser && local&otherRead == 0:
		return local&0o550 | ownerRead
	case local&ownerExecute != 0:
		return 0o555
	}
	return 0o444
}

// deployedReference returns a reference with the mode and the owner that it has in a deployed container, which may be nil.
func deployedReference(r fileRef, deployed *swarm.ContainerSpec) fileRef {
	if deployed == nil {
		return r
	}
	for _, had := range deployed.Secrets {
		if had.SecretName == r.name && had.File != nil && had.File.Name == r.target {
			r.uid, r.gid, r.mode = had.File.UID, had.File.GID, had.File.Mode
		}
	}
	return r
}
