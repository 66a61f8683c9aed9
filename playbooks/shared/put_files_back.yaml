summary: Undo `set_files_aside`.
parameters:
  directory: { type: text, description: The directory that the files were in. }
  files: { type: text_list, description: Their former paths. }
steps:
  - name: put_files_back
    type: command
    undoes: move_files
    argv: [mv, --no-clobber, "--target-directory=${with.directory}", --,
      "${with.files.map(file, with.directory + '.' + incident.id + '/' + file.basename())}"]
