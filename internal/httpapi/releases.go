package httpapi

import "shoal/internal/routes"

func (s *server) releaseRoutes() routes.Table[who, where, handler] { return nil }
