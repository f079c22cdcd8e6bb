// SPDX-License-Identifier: Apache-2.0

// The node plugin's socket, on which it registers with the kubelet and serves CSI. It has no credential.

package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

const socketCheckInterval = 2 * time.Second

type plugin struct {
	csi.UnimplementedIdentityServer
	csi.UnimplementedNodeServer
	registration.UnimplementedRegistrationServer

	sysfs      string
	maxVolumes int64
	busy       sync.Map   // the IDs of volumes with a call in progress
	fatal      chan error // ends the program, so that it is started again
}

func runPlugin(args []string) error {
	p := &plugin{fatal: make(chan error, 1)}
	flags := flag.NewFlagSet("kedge-kubernetes node", flag.ExitOnError)
	kubelet := flags.String("kubelet-directory", "/var/lib/kubelet", "the kubelet's --root-dir")
	flags.StringVar(&p.sysfs, "sysfs", "/sys", "where sysfs is mounted")
	flags.Int64Var(&p.maxVolumes, "volume-slots", 16, "the VM's volume-slots")
	parse(flags, args)

	path := filepath.Join(*kubelet, "plugins_registry", driverName+".sock")
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	_ = os.Remove(path) // Listen reports what is left
	umask := syscall.Umask(0o077)
	listener, err := net.Listen("unix", path)
	if syscall.Umask(umask); err != nil {
		return err
	}
	go func() { p.fatal <- p.server().Serve(listener) }()
	log.Printf("kedge-kubernetes %s: serving on %s", version, path)
	for {
		select {
		case err := <-p.fatal:
			return err
		case <-time.After(socketCheckInterval):
			if _, err := os.Stat(path); err != nil { // as after `kubeadm reset`
				return err
			}
		}
	}
}

func (p *plugin) server() *grpc.Server {
	server := grpc.NewServer(grpc.UnaryInterceptor(p.intercept))
	registration.RegisterRegistrationServer(server, p)
	csi.RegisterIdentityServer(server, p)
	csi.RegisterNodeServer(server, p)
	return server
}

// pathOf returns the path that a call on a volume requires.
func pathOf(request any) string {
	switch r := request.(type) {
	case interface{ GetTargetPath() string }:
		return r.GetTargetPath()
	case interface{ GetVolumePath() string }:
		return r.GetVolumePath()
	case interface{ GetStagingTargetPath() string }:
		return r.GetStagingTargetPath()
	}
	return ""
}

// intercept allows one change at a time for each volume. A call continues after the kubelet has given up on it.
func (p *plugin) intercept(ctx context.Context, request any, call *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	volume, isOnVolume := request.(interface{ GetVolumeId() string })
	if !isOnVolume {
		return handle(ctx, request)
	}
	id, path := volume.GetVolumeId(), pathOf(request)
	if id == "" || path == "" {
		return nil, status.Error(codes.InvalidArgument, "the volume ID and the path are required")
	} else if call.FullMethod == csi.Node_NodeGetVolumeStats_FullMethodName {
		return handle(ctx, request)
	} else if _, isBusy := p.busy.LoadOrStore(id, true); isBusy {
		return nil, status.Errorf(codes.Aborted, "another operation on the volume %s is in progress", id)
	}
	defer p.busy.Delete(id)
	response, err := handle(ctx, request)
	if err != nil && status.Code(err) == codes.Unknown {
		err = status.Errorf(codes.Internal, "volume %s: %v", id, err)
	}
	log.Printf("%s %s at %s: %s", filepath.Base(call.FullMethod), id, path,
		strings.TrimSpace(status.Code(err).String()+" "+status.Convert(err).Message()))
	return response, err
}

func (p *plugin) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{Type: registration.CSIPlugin, Name: driverName, SupportedVersions: []string{"1.0.0"}}, nil
}

func (p *plugin) NotifyRegistrationStatus(_ context.Context, r *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	if !r.PluginRegistered {
		p.fatal <- errors.New("the kubelet refused the registration: " + r.Error)
	} else {
		log.Print("registered with the kubelet")
	}
	return &registration.RegistrationStatusResponse{}, nil
}

func (p *plugin) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: driverName, VendorVersion: version}, nil
}

func (p *plugin) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	online := &csi.PluginCapability_VolumeExpansion{Type: csi.PluginCapability_VolumeExpansion_ONLINE}
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		{Type: &csi.PluginCapability_VolumeExpansion_{VolumeExpansion: online}}}}, nil
}

func (p *plugin) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

func (p *plugin) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	response := &csi.NodeGetCapabilitiesResponse{}
	for _, call := range []csi.NodeServiceCapability_RPC_Type{csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS, csi.NodeServiceCapability_RPC_EXPAND_VOLUME} {
		response.Capabilities = append(response.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: call}}})
	}
	return response, nil
}

func (p *plugin) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	uuid, err := os.ReadFile(p.sysfs + "/class/dmi/id/product_uuid")
	if err != nil {
		return nil, status.Errorf(codes.Internal, "%v; run the plugin as root in a Kedge VM", err)
	}
	return &csi.NodeGetInfoResponse{NodeId: strings.TrimSpace(string(uuid)), MaxVolumesPerNode: p.maxVolumes}, nil
}
