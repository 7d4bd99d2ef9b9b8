package doctor

import "github.com/shoal-cluster/shoal/cluster/api"

// CheckImages is the doctor check for images that exist only on nodes and not in any registry.
const CheckImages = "images"

// imageCopies warns about services whose image is lost, or would be lost if a single node failed.
func (f *findings) imageCopies(all []api.ImageProblem) {
	for _, p := range all {
		if !p.Earlier {
			f.warn(CheckImages, p.Service, oneLine(p.Text), p.Remedy)
		}
	}
}
