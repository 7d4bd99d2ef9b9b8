package api

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// ImageVolume is a VOLUME that an image declares below one of a task's mount points. The Docker engine mounts
// an anonymous volume there, so the data at that path is not stored in the volume that the user mounted.
//
// Nodes report an ImageVolume as a warning in the task's status, because managers of all releases store such
// warnings.
type ImageVolume struct {
	Path string // Path is the path in the container.
	// Mount is the name of the volume that is mounted at a parent directory of Path, or the host path if that
	// mount is a bind mount.
	Mount string
}

// ImageVolumePrefix is the prefix of the warning about an ImageVolume, both in a task's status and in the
// notes of an Explanation. Clients that wait for a service show these notes when the wait ends.
const ImageVolumePrefix = "the image's VOLUME "

// These are the fixed middle and final parts of the warning that an image's VOLUME is not stored in the
// volume that the user mounted. Managers parse the warning by these parts.
const (
	imageVolumeMiddle = " is not stored in "
	imageVolumeSuffix = ": its data is in an anonymous volume, and is lost when the task is replaced"
)

// String returns the warning that the data in the image's VOLUME is not stored in the volume that the user mounted.
func (v ImageVolume) String() string {
	return ImageVolumePrefix + v.Path + imageVolumeMiddle + v.Mount + imageVolumeSuffix
}

// Remedy tells the user how to avoid losing the data in the image volume.
func (v ImageVolume) Remedy() string {
	return "copy the data out of the container, and mount a volume at " + v.Path
}

// WithImageVolumes appends a warning for each image volume to a task's status message, unless the message
// already contains that warning.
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
