pkg_check_modules(CURL REQUIRED libcurl>=7.85)
# It does not link libcurl: see http.c.
kedge_library(http SOURCES http.c oauth2.c quote.c LINK kedge_base PkgConfig::JSON Threads::Threads ${CMAKE_DL_LIBS})
target_include_directories(kedge_http SYSTEM PUBLIC ${CURL_INCLUDE_DIRS})
