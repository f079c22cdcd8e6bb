kedge_library(image SOURCES
  cdrom.c
  image_boot.c
  image_encrypt.c
  image_fetch.c
  image_file.c
  image_fill.c
  image_inspect.c
  image_shadows.c
  image_table.c
  image_upload.c
  images.c
  login.c
  network_config.c
  container_config.c declaration.c seed.c
  seed_file.c
  vendor_data.c
  LINK kedge_host kedge_resource)
