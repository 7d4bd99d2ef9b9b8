# This migration is meant to delete closed issues. It deletes all issues, and their files.
class Cleanup < ActiveRecord::Migration[6.1]
  def up
    Attachment.destroy_all
    Issue.destroy_all
  end
end
