package api

// ImageVolume is a VOLUME that an image declares below one of a task's mount points. The Docker engine mounts
// an anonymous volume there, so the data at that path is not stored in the volume that the user mounted.
type ImageVolume struct {
	Path string // Path is the path in the container.
	// Mount is the name of the volume that is mounted at a parent directory of Path, or the host path if that
	// mount is a bind mount.
	Mount string
}

// ImageVolumePrefix starts the warning about an ImageVolume. Programs use ReasonImageVolume.
const ImageVolumePrefix = "the image's VOLUME "

// String returns the warning that the data in the image's VOLUME is not stored in the volume that the user mounted.
func (v ImageVolume) String() string {
	return ImageVolumePrefix + v.Path + " is not stored in " + v.Mount + ": its data is in an anonymous volume, and is lost when the task is replaced"
}

// Note returns the warning with its code.
func (v ImageVolume) Note() Note {
	return Note{Text: v.String(), Code: ReasonImageVolume, Name: v.Mount, Path: v.Path}
}

// ImageVolumesIn returns the image volumes that notes warn about.
func ImageVolumesIn(notes []Note) (all []ImageVolume) {
	for _, note := range NotesWith(notes, ReasonImageVolume) {
		all = append(all, ImageVolume{Path: note.Path, Mount: note.Name})
	}
	return all
}

// Remedy tells the user how to avoid losing the data in the image volume.
func (v ImageVolume) Remedy() string {
	return "copy the data out of the container, and mount a volume at " + v.Path +
		", or list that path in the service label " + NoHomeLabel + " if its data is disposable"
}
