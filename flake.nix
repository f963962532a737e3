{
  description = "Mission control for bare metal, in a terminal";

  inputs.nixpkgs.url = "github:NixOS/nixpkgs/nixos-unstable";

  outputs = { self, nixpkgs }:
    let
      each = nixpkgs.lib.genAttrs [ "x86_64-linux" "aarch64-linux" ];
    in
    {
      packages = each (system: rec {
        plasmatui = nixpkgs.legacyPackages.${system}.callPackage ./nix/package.nix { };
        default = plasmatui;
      });

      apps = each (system: {
        default = {
          type = "app";
          program = nixpkgs.lib.getExe self.packages.${system}.default;
          meta = { inherit (self.packages.${system}.default.meta) description; };
        };
      });

      checks = each (system: {
        update = (import ./nix/check.nix { nixpkgs = nixpkgs.outPath; inherit system; }).test;
      });

      overlays.default = final: _: { plasmatui = final.callPackage ./nix/package.nix { }; };

      # The module takes this flake's package: an older nixpkgs of the host may have libraries that are too old.
      nixosModules.default = { lib, pkgs, ... }: {
        imports = [ ./nix/module.nix ];
        services.plasmatui.package = lib.mkDefault self.packages.${pkgs.stdenv.hostPlatform.system}.default;
      };
    };
}
