package httpapi

import (
	"net/http"

	"shoal/internal/api"
	"shoal/service/volumeapi"
)

func (s *server) volumeList(w http.ResponseWriter, r *request) error {
	measure, err := r.flag("size")
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, volumeapi.List(r.Context(), r.control, measure))
}

func (s *server) volumeInspect(w http.ResponseWriter, r *request) error {
	measure, err := r.flag("size")
	if err != nil {
		return err
	}
	found, err := volumeapi.Get(r.Context(), r.control, r.named(), measure)
	return respond(w, found, err)
}

func (s *server) volumeUpdate(w http.ResponseWriter, r *request) error {
	var change api.VolumeChange
	if err := readJSON(w, r.Request, &change); err != nil {
		return err
	}
	return done(w, volumeapi.Update(r.Context(), r.control, r.named(), change))
}

func (s *server) volumeRemove(w http.ResponseWriter, r *request) error {
	force, err := r.flag("force")
	if err != nil {
		return err
	}
	keepData, err := r.flag("keep-data")
	if err != nil {
		return err
	}
	remove := volumeapi.Remove
	if keepData {
		remove = volumeapi.Forget
	}
	return done(w, remove(r.Context(), r.control, r.named(), force))
}

func (s *server) trashList(w http.ResponseWriter, r *request) error {
	return writeJSON(w, http.StatusOK, volumeapi.Trash(r.Context(), r.control))
}
