require "sidekiq"
Redis.silence_deprecations = true
class Notify
  include Sidekiq::Worker
  def perform = logger.info("notified the watchers")
end
