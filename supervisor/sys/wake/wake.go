// Package wake notifies a goroutine that it has work to do.
package wake

// Up sends on c without waiting. If c has a buffer of one element, all calls until the next receive count as one.
func Up(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
