variables {
  package_url    = "https://example.org/interlock_0.2.0_amd64.deb"
  package_sha256 = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
}

run "installs_the_package" {
  assert {
    condition     = startswith(output.text, "#cloud-config\n")
    error_message = "cloud-init would ignore this text"
  }
  assert {
    condition     = yamldecode(output.text).runcmd[0] == ["/usr/local/sbin/install-interlock", var.package_url, var.package_sha256]
    error_message = "the package is not installed with its checksum"
  }
}

run "refuses_a_password" {
  command = plan
  variables { package_url = "https://me:secret@example.org/interlock_0.2.0_amd64.deb" }
  expect_failures = [var.package_url]
}

run "refuses_plain_http" {
  command = plan
  variables { package_url = "http://example.org/interlock_0.2.0_amd64.deb" }
  expect_failures = [var.package_url]
}

run "refuses_a_short_checksum" {
  command = plan
  variables { package_sha256 = "0123" }
  expect_failures = [var.package_sha256]
}
