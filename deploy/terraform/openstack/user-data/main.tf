# Text for cloud-init that installs the release package. It needs no provider, and it has no secret: programs on a machine can
# read its user data. Certificates and keys come later, over ssh.
terraform {
  required_version = ">= 1.5"
}

variable "package_url" {
  description = "Where the machine downloads interlock_VERSION_ARCH.deb."
  type        = string
  validation {
    condition     = can(regex("^https://[A-Za-z0-9._~:/?#@!$&()*+,;=%\\[\\]-]+\\.deb$", var.package_url)) && !can(regex("://[^/]*@", var.package_url))
    error_message = "Give an https:// address that ends with .deb, without a user name or password: programs on the machine can read it."
  }
}

variable "package_sha256" {
  description = "The checksum of this file, from SHA256SUMS of the release."
  type        = string
  validation {
    condition     = can(regex("^[0-9a-f]{64}$", var.package_sha256))
    error_message = "Give the 64 hex digits that SHA256SUMS has for the package."
  }
}

locals {
  # YAML takes JSON, so no value can end its string.
  config = {
    package_update = true
    packages       = ["ca-certificates", "chrony", "curl"]
    write_files = [{
      path        = "/usr/local/sbin/install-interlock"
      permissions = "0755"
      content     = file("${path.module}/install-interlock")
    }]
    runcmd = [["/usr/local/sbin/install-interlock", var.package_url, var.package_sha256]]
  }
}

output "text" {
  description = "The user data of a guard node or a signer machine."
  value       = "#cloud-config\n${jsonencode(local.config)}\n"
}
