package api

// Image is an image that was loaded from an archive, or that a set uses.
type Image struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Digest    string `json:"digest"`
	// Size is the number of bytes that a node downloads.
	Size          int64    `json:"size"`
	Architectures []string `json:"architectures"`
	Loaded        bool     `json:"loaded,omitempty"`
	// Nodes have reported that they have the image.
	Nodes []string `json:"nodes"`
	Sets  []string `json:"sets"`
}

// ImageMode is the body of a request that sets the image mode of new sets.
type ImageMode struct {
	// Mode is Pull or Host.
	Mode string `json:"mode"`
}

// ImageArchiveType is the media type of an OCI archive in a request.
const ImageArchiveType = "application/x-tar"
