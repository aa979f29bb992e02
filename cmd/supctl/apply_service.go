package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"supd/supervisor/client"
	"supd/supervisor/core/closed"
	"supd/supervisor/spec"
)

// unknownServiceField matches the error with which release 0.3.0 and earlier refuse a service that forwards connections.
var unknownServiceField = regexp.MustCompile(`unknown field "(type|address|allow|nodePort|targetPort)"`)

// applyWithServices sends a request. If the leader is too old to forward connections, it sends the request again with
// the Kubernetes Services in their closed form.
func (a *app) applyWithServices(ctx context.Context, c *client.Client, req client.ApplyRequest, o client.WriteOptions) ([]client.Applied, error) {
	items, err := c.Apply(ctx, req, o)
	forwards := func(it client.ApplyItem) bool { return it.Service != nil && it.Service.Spec.Forwards() }
	if err == nil || !unknownServiceField.MatchString(err.Error()) || !slices.ContainsFunc(req.Items, forwards) {
		return items, err
	}

	req.Items = slices.Clone(req.Items)
	for i, it := range req.Items {
		if !forwards(it) {
			continue
		}
		service := *it.Service
		if !closed.Applies(&service.Spec) {
			return nil, earlierLeaderError(&service)
		}

		a.warnOnce(fmt.Sprintf("the %s service %s is only a DNS name, because the cluster runs a version of supd that cannot forward connections. "+
			"Clients must connect directly to the members' addresses", service.Spec.Type, service.Metadata.Name))
		if service.Spec, err = closed.Spec(&service); err != nil {
			return nil, usagef("cannot apply service %s: %v", service.Metadata.Name, err)
		}
		req.Items[i].Service = &service
	}
	return c.Apply(ctx, req, o)
}

func earlierLeaderError(s *spec.Service) error {
	return spec.Errorf(spec.CodeInvalid, "cannot apply service %s: the cluster runs a version of supd that cannot forward connections. "+
		"Upgrade supd on all nodes first", s.Metadata.Name)
}
