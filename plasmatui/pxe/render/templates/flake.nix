# This file is yours. plasmatui has written it once, and never changes it.
{
  description = "Nodes and netboot images";

  inputs = {
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.11";
    disko.url = "github:nix-community/disko";
    disko.inputs.nixpkgs.follows = "nixpkgs";
  };

  outputs = { self, nixpkgs, disko, ... }@inputs: import ./fleet.nix {
    inherit inputs;
    # Modules for all nodes, beside those in modules/. Add those of your inputs here.
    modules = [
      ({ lib, ... }: {
        # Frees the space of the generations that were deleted.
        nix.gc = { automatic = lib.mkDefault true; dates = lib.mkDefault "weekly"; };
        # A kernel that panics in its trial boot goes back to the old system, also without a BMC.
        boot.kernelParams = [ "panic=30" ];
        # The git commit, for `plasmatui generations`.
        system.configurationRevision = lib.mkDefault (self.rev or self.dirtyRev or null);
      })
    ];
  };
}
