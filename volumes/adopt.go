package volumes

// fromOtherCluster reports whether the marker may name another cluster.
func (v place) fromOtherCluster() bool {
	return v.claim.From != "" && v.claim.From != v.marker.ClusterID
}

// formerMarker returns the marker that the volume had in its previous cluster.
func (v place) formerMarker() Marker {
	m := v.marker
	m.ClusterID = v.claim.From
	return m
}

// adopt rewrites the marker of another cluster's volume directory to ours. It resets the claim's epoch first, so that a
// volume directory marked as ours never has the other cluster's epochs.
func (p *Pool) adopt(volumeDir *folder, v place) error {
	if !v.fromOtherCluster() || p.disk.checkMarker(volumeDir, v.marker) == nil {
		return nil
	}

	free, err := p.takeLocks(volumeDir)
	if err != nil {
		return err
	}
	defer free()

	// The marks have the other cluster's epochs, so this is the last chance to notice an unfinished copy.
	if err := p.checkData(volumeDir, v); err != nil {
		return err
	}
	h, err := p.disk.readClaim(volumeDir, v.claim.UID)
	if err != nil {
		return err
	}
	if empty, err := p.emptyData(volumeDir); err != nil {
		return err
	} else if len(h.Beside) == 0 && !h.Fresh && !empty {
		h.Beside = []string{v.claim.Template} // a claim of release 0.1.0: only its epoch showed that it was used
	}

	h.Epoch, h.Node, h.HasMarks = 0, "", false
	if err := p.disk.writeRecord(volumeDir, claimName, h); err != nil {
		return err
	}
	if err := p.disk.writeRecord(volumeDir, markName, v.marker); err != nil {
		return err
	}

	p.log.Info("adopted volume from another cluster", "namespace", v.claim.Namespace, "volume", v.claim.Name, "path", v.path, "cluster", v.claim.From)
	return nil
}

// Others lists the other directories in place that have the volume's name and hold data, of any cluster, except
// abandoned ones.
func (p *Pool) Others(c Claim) (others []Found, err error) {
	defer setOp("check for existing directories of volume "+c.Name, &err)
	base, err := p.base()
	if err != nil {
		return nil, ignoreMissing(err)
	}
	defer base.close()
	ns, err := p.disk.open(base, c.Namespace)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	defer ns.close()

	names, err := p.recent.withPrefix(ns, c.Name+".")
	for _, n := range names {
		if n == c.Name+"."+uid8(c.UID) {
			continue
		}
		f := Found{Path: ns.at(n), Namespace: c.Namespace, Place: PlaceLive}
		p.identify(ns, n, &f)
		if f.Used && !f.Abandoned {
			others = append(others, f)
		}
	}
	return others, err
}

// used reports whether the member has run on the directory.
func (p *Pool) used(volumeDir *folder, h claimRecord) (bool, error) {
	if h.Fresh || len(h.Beside) > 0 {
		return !h.Fresh, nil
	}
	// A claim of release 0.1.0. It was written before the first init step, so only the content shows use.
	empty, err := p.emptyData(volumeDir)
	return h.Epoch > 0 && !empty, err
}
