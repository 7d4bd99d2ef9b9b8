package httpapi

import "shoal/internal/routes"

func (s *server) buildRoutes() routes.Table[who, where, handler] { return nil }
