package api

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// ImageVolume is a VOLUME of an image below one of a task's mount points. The engine mounts an anonymous
// volume there, so the data at that path is not in the volume that the user mounted.
//
// Nodes report it as a warning in the task's status, which managers of all releases store.
type ImageVolume struct {
	Path string // in the container
	// Mount is the name of the volume above Path, or the host path if that is a bind mount.
	Mount string
}

// ImageVolumePrefix begins the warning about an ImageVolume, in a task's status and in the notes of an
// Explanation. Clients that wait for a service show these notes at the end.
const ImageVolumePrefix = "the image's VOLUME "

// The other fixed parts of the warning. Managers parse them.
const (
	imageVolumeMiddle = " is not stored in "
	imageVolumeSuffix = ": its data is in an anonymous volume, and is lost when the task is replaced"
)

// String returns the warning.
func (v ImageVolume) String() string {
	return ImageVolumePrefix + v.Path + imageVolumeMiddle + v.Mount + imageVolumeSuffix
}

// Remedy says what a user can do about it.
func (v ImageVolume) Remedy() string {
	return "copy the data out of the container, and mount a volume at " + v.Path
}

// WithImageVolumes adds the warnings that a task's message does not have yet.
func WithImageVolumes(message string, all []ImageVolume) string {
	for _, v := range all {
		switch warning := v.String(); {
		case strings.Contains(message, warning):
		case strings.Contains(message, warningMark):
			message += "; " + warning
		default:
			message = WithWarning(message, warning)
		}
	}
	return message
}

// ImageVolumesOf returns the image volumes that a task's status warns about.
func ImageVolumesOf(s swarm.TaskStatus) (all []ImageVolume) {
	rest := Warning(s)
	for {
		_, after, begins := strings.Cut(rest, ImageVolumePrefix)
		text, after, ends := strings.Cut(after, imageVolumeSuffix)
		if !begins || !ends {
			return all
		}
		if path, mount, ok := strings.Cut(text, imageVolumeMiddle); ok {
			all = append(all, ImageVolume{Path: path, Mount: mount})
		}
		rest = after
	}
}
