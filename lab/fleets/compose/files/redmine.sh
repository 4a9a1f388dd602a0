# Runs during the image build. Configures Redmine to read its settings from the environment, cache in Redis and send mail through Sidekiq.
C=/etc/redmine/default
cat >$C/database.yml <<'Y'
production:
  adapter: postgresql
  database: redmine
  host: <%= ENV["DB_HOST"] %>
  username: redmine
  password: <%= ENV["DB_PASSWORD"] %>
  encoding: utf8
Y
cat >$C/configuration.yml <<'Y'
production:
  email_delivery:
    delivery_method: :smtp
    smtp_settings: {address: <%= ENV["SMTP_HOST"] %>, port: 1025}
Y
cat >config/additional_environment.rb <<'R'
$stdout.sync = true
config.logger = ActiveSupport::TaggedLogging.new(Logger.new($stdout))
config.log_level = :info
config.cache_store = :redis_cache_store, {url: ENV["REDIS_URL"]}
config.active_job.queue_adapter = :sidekiq
R
printf 'gem "puma"\ngem "redis"\ngem "sidekiq"\n' >Gemfile.local
chmod -R a+rX /etc/redmine; rm -f /var/lib/redmine/Gemfile.lock; bundle install --local --quiet
mkdir -p /var/lib/redmine/default/files /var/cache/redmine/default/tmp /var/log/redmine/default
chown -R www-data /var/lib/redmine /var/cache/redmine /var/log/redmine
