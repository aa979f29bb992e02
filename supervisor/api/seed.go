package api

// Seed is the response to GET /v1/internal/seed. It contains the cluster secret.
type Seed struct {
	Seed string `json:"seed"`
}
