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
	deployed := func() fileRef {
		return deployedReference(r, c.disk.inputs.deployedContainer(c.deployedName(c.stack, key)))
	}
	info, err := os.Stat(file)
	if err != nil {
		return deployed() // A checkout without the file keeps the secret's content, so it keeps the mode, too.
	}
	uid, gid, hasOwner := projectdir.OwnerOf(info)
	owned := r
	owned.uid, owned.gid = strconv.Itoa(uid), strconv.Itoa(gid)
	user, _, _ := strings.Cut(s.User, ":")
	// An entrypoint that starts as root may change to a user who could not read a private file.
	mayBePrivate := hasOwner && user != "" && user != "0" && info.Mode()&otherRead == 0
	if mayBePrivate && owned.uid != user {
		// A private file that the container's user already has stays theirs, whoever owns this checkout.
		if had := deployed(); had.uid == user && had.mode&otherRead == 0 {
			owned = had
		}
	}
	r.mode = modeInContainer(info.Mode(), mayBePrivate && owned.uid == user)
	if r.mode&otherRead == 0 {
		r.uid, r.gid = owned.uid, owned.gid
	}
	return r
}

const (
	otherRead    fs.FileMode = 0o004
	ownerRead    fs.FileMode = 0o400
	ownerExecute fs.FileMode = 0o100
)

func modeInContainer(local fs.FileMode, isPrivate bool) fs.FileMode {
	switch {
	case !local.IsRegular():
		return 0o444
	case isPrivate:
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
	for _, had := range deployed.Configs {
		if had.ConfigName == r.name && had.File != nil && had.File.Name == r.target {
			r.uid, r.gid, r.mode = had.File.UID, had.File.GID, had.File.Mode
		}
	}
	return r
}
