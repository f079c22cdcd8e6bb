foreach(feature audit backup balancer encryption fleet gitops identity metrics notification planning policy sets web)
  add_subdirectory(${feature})
endforeach()
